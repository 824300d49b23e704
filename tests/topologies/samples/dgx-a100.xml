<system version="1">
  <cpu host_hash="0x8393fb66b8b750c5" numaid="3" affinity="00000000,ffff0000" arch="x86_64" vendor="AuthenticAMD" familyid="143" modelid="49">
    <pci busid="0000:3f:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
      <pci busid="0000:30:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
        <pci busid="0000:17:00.0" class="0x030200" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <gpu dev="0" sm="80" rank="0" gdr="1">
            <nvlink target="0000:c4:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c5:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c6:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c7:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c8:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c9:00.0" count="2" tclass="0x068000"/>
          </gpu>
        </pci>
        <pci busid="0000:1c:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <nic>
            <net name="mlx5_0" dev="0" speed="200000" port="1" latency="0.000000" guid="0x64774a0003a10000" maxconn="131072" gdr="1"/>
          </nic>
        </pci>
      </pci>
      <pci busid="0000:31:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
        <pci busid="0000:27:00.0" class="0x030200" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <gpu dev="1" sm="80" rank="1" gdr="1">
            <nvlink target="0000:c4:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c5:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c6:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c7:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c8:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c9:00.0" count="2" tclass="0x068000"/>
          </gpu>
        </pci>
        <pci busid="0000:2c:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <nic>
            <net name="mlx5_1" dev="1" speed="200000" port="1" latency="0.000000" guid="0x64774a0003a10001" maxconn="131072" gdr="1"/>
          </nic>
        </pci>
      </pci>
    </pci>
  </cpu>
  <cpu host_hash="0x8393fb66b8b750c5" numaid="1" affinity="00000000,ffff0000" arch="x86_64" vendor="AuthenticAMD" familyid="143" modelid="49">
    <pci busid="0000:10:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
      <pci busid="0000:12:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
        <pci busid="0000:37:00.0" class="0x030200" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <gpu dev="2" sm="80" rank="2" gdr="1">
            <nvlink target="0000:c4:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c5:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c6:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c7:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c8:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c9:00.0" count="2" tclass="0x068000"/>
          </gpu>
        </pci>
        <pci busid="0000:3c:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <nic>
            <net name="mlx5_2" dev="2" speed="200000" port="1" latency="0.000000" guid="0x64774a0003a10002" maxconn="131072" gdr="1"/>
          </nic>
        </pci>
      </pci>
      <pci busid="0000:13:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
        <pci busid="0000:47:00.0" class="0x030200" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <gpu dev="3" sm="80" rank="3" gdr="1">
            <nvlink target="0000:c4:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c5:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c6:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c7:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c8:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c9:00.0" count="2" tclass="0x068000"/>
          </gpu>
        </pci>
        <pci busid="0000:4c:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <nic>
            <net name="mlx5_3" dev="3" speed="200000" port="1" latency="0.000000" guid="0x64774a0003a10003" maxconn="131072" gdr="1"/>
          </nic>
        </pci>
      </pci>
    </pci>
    <pci busid="0000:61:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
      <nic>
        <net name="mlx5_4" dev="4" speed="100000" port="2" latency="0.000000" guid="0x64774a0003a10004" maxconn="131072" gdr="1"/>
      </nic>
    </pci>
  </cpu>
  <cpu host_hash="0x8393fb66b8b750c5" numaid="7" affinity="00000000,ffff0000" arch="x86_64" vendor="AuthenticAMD" familyid="143" modelid="49">
    <pci busid="0000:70:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
      <pci busid="0000:74:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
        <pci busid="0000:57:00.0" class="0x030200" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <gpu dev="4" sm="80" rank="4" gdr="1">
            <nvlink target="0000:c4:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c5:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c6:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c7:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c8:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c9:00.0" count="2" tclass="0x068000"/>
          </gpu>
        </pci>
        <pci busid="0000:5c:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <nic>
            <net name="mlx5_6" dev="6" speed="200000" port="1" latency="0.000000" guid="0x64774a0003a10006" maxconn="131072" gdr="1"/>
          </nic>
        </pci>
      </pci>
      <pci busid="0000:75:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
        <pci busid="0000:67:00.0" class="0x030200" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <gpu dev="5" sm="80" rank="5" gdr="1">
            <nvlink target="0000:c4:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c5:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c6:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c7:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c8:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c9:00.0" count="2" tclass="0x068000"/>
          </gpu>
        </pci>
        <pci busid="0000:6c:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <nic>
            <net name="mlx5_7" dev="7" speed="200000" port="1" latency="0.000000" guid="0x64774a0003a10007" maxconn="131072" gdr="1"/>
          </nic>
        </pci>
      </pci>
    </pci>
  </cpu>
  <cpu host_hash="0x8393fb66b8b750c5" numaid="5" affinity="00000000,ffff0000" arch="x86_64" vendor="AuthenticAMD" familyid="143" modelid="49">
    <pci busid="0000:50:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
      <pci busid="0000:56:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
        <pci busid="0000:77:00.0" class="0x030200" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <gpu dev="6" sm="80" rank="6" gdr="1">
            <nvlink target="0000:c4:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c5:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c6:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c7:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c8:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c9:00.0" count="2" tclass="0x068000"/>
          </gpu>
        </pci>
        <pci busid="0000:7c:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <nic>
            <net name="mlx5_8" dev="8" speed="200000" port="1" latency="0.000000" guid="0x64774a0003a10008" maxconn="131072" gdr="1"/>
          </nic>
        </pci>
      </pci>
      <pci busid="0000:57:00.0" class="0x060400" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
        <pci busid="0000:87:00.0" class="0x030200" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <gpu dev="7" sm="80" rank="7" gdr="1">
            <nvlink target="0000:c4:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c5:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c6:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c7:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c8:00.0" count="2" tclass="0x068000"/>
            <nvlink target="0000:c9:00.0" count="2" tclass="0x068000"/>
          </gpu>
        </pci>
        <pci busid="0000:8c:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
          <nic>
            <net name="mlx5_9" dev="9" speed="200000" port="1" latency="0.000000" guid="0x64774a0003a10009" maxconn="131072" gdr="1"/>
          </nic>
        </pci>
      </pci>
    </pci>
    <pci busid="0000:e1:00.0" class="0x020700" vendor="0x10de" device="0x2330" subsystem_vendor="0x10de" subsystem_device="0x16c1" link_speed="16.0 GT/s PCIe" link_width="16">
      <nic>
        <net name="mlx5_5" dev="5" speed="100000" port="2" latency="0.000000" guid="0x64774a0003a10005" maxconn="131072" gdr="1"/>
      </nic>
    </pci>
  </cpu>
</system>
